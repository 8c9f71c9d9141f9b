//! The types of Java, their subtyping, and the type that each CQL type has in a body.

use std::fmt;
use std::sync::Arc;

use cql_types::CqlType;

/// A primitive type. The numbers are in the order of widening.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Primitive {
    Boolean,
    Byte,
    Short,
    Char,
    Int,
    Long,
    Float,
    Double,
}

impl Primitive {
    pub(crate) const ALL: [Self; 8] = [
        Self::Boolean,
        Self::Byte,
        Self::Short,
        Self::Char,
        Self::Int,
        Self::Long,
        Self::Float,
        Self::Double,
    ];

    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|it| it.name() == name)
    }

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Boolean => "boolean",
            Self::Byte => "byte",
            Self::Short => "short",
            Self::Char => "char",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
        }
    }

    pub(crate) fn wrapper(self) -> Class {
        match self {
            Self::Boolean => Class::Boolean,
            Self::Byte => Class::Byte,
            Self::Short => Class::Short,
            Self::Char => Class::Character,
            Self::Int => Class::Integer,
            Self::Long => Class::Long,
            Self::Float => Class::Float,
            Self::Double => Class::Double,
        }
    }

    pub(crate) fn is_number(self) -> bool {
        self != Self::Boolean
    }

    pub(crate) fn is_integral(self) -> bool {
        self.is_number() && self <= Self::Long
    }

    pub(crate) fn widens_to(self, other: Self) -> bool {
        self == other || self.is_number() && self < other && other != Self::Char
    }
}

/// The package that Cassandra replaces with its own throughout a body.
pub(crate) const DRIVER_PACKAGE: &str = "com.datastax.driver.core.";
const CASSANDRA_PACKAGE: &str = "org.apache.cassandra.cql3.functions.types.";

macro_rules! classes {
    ($($package:tt { $($class:ident $arity:literal $parent:ident,)* })*) => {
        /// A class or interface of the library.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        #[expect(clippy::upper_case_acronyms, clippy::enum_variant_names, reason = "these are Java's names")]
        pub(crate) enum Class { $($($class,)*)* }

        impl Class {
            pub(crate) const ALL: &[Self] = &[$($(Self::$class,)*)*];

            /// Two classes of `java.time` go by their full names, since Cassandra has classes with their simple ones.
            pub(crate) fn name(self) -> &'static str {
                if matches!(self, Self::IsoDate | Self::IsoDuration) {
                    return self.full_name();
                }
                match self { $($(Self::$class => stringify!($class),)*)* }
            }

            pub(crate) fn full_name(self) -> &'static str {
                match self {
                    Self::IsoDate => return "java.time.LocalDate",
                    Self::IsoDuration => return "java.time.Duration",
                    _ => {}
                }
                match self { $($(Self::$class => concat!($package, stringify!($class)),)*)* }
            }

            fn package(self) -> &'static str {
                match self { $($(Self::$class => $package,)*)* }
            }

            /// The number of type parameters. A generic parent has the same ones.
            pub(crate) fn arity(self) -> usize {
                match self { $($(Self::$class => $arity,)*)* }
            }

            fn parent(self) -> Self {
                match self { $($(Self::$class => Self::$parent,)*)* }
            }
        }
    };
}

classes! {
    "java.lang." {
        Object 0 Object, Class 1 Object, Boolean 0 Object, Character 0 Object, Number 0 Object,
        Byte 0 Number, Short 0 Number, Integer 0 Number, Long 0 Number, Float 0 Number, Double 0 Number,
        Math 0 Object, CharSequence 0 Object, String 0 CharSequence, StringBuilder 0 CharSequence,
        System 0 Object, Iterable 1 Object,
    }
    "java.util." {
        Iterator 1 Object, Collection 1 Iterable, List 1 Collection, ArrayList 1 List, LinkedList 1 List,
        Set 1 Collection, HashSet 1 Set, LinkedHashSet 1 HashSet, SortedSet 1 Set, TreeSet 1 SortedSet,
        Map 2 Object, HashMap 2 Map, LinkedHashMap 2 HashMap, SortedMap 2 Map, TreeMap 2 SortedMap,
        Arrays 0 Object, Collections 0 Object, Objects 0 Object, Date 0 Object, UUID 0 Object,
    }
    "java.util.Map." { Entry 2 Object, }
    "java.math." { BigInteger 0 Number, BigDecimal 0 Number, MathContext 0 Object, RoundingMode 0 Object, }
    "java.net." { InetAddress 0 Object, }
    "java.nio." { ByteBuffer 0 Object, }
    "org.apache.cassandra.cql3.functions.types." {
        TupleValue 0 Object, UDTValue 0 Object, LocalDate 0 Object, Duration 0 Object,
        // Release 0.5 has the classes above.
        TupleType 0 Object, UserType 0 Object,
    }
    "java.util." {
        StringJoiner 0 Object, Random 0 Object, Locale 0 Object, TimeZone 0 Object, Calendar 0 Object,
        GregorianCalendar 0 Calendar, Base64 0 Object,
    }
    "java.util.Base64." { Encoder 0 Object, Decoder 0 Object, }
    "java.util.regex." { Pattern 0 Object, Matcher 0 Object, }
    "java.text." { DateFormat 0 Object, SimpleDateFormat 0 DateFormat, ParseException 0 Exception, }
    "java.time." {
        Instant 0 Temporal, IsoDate 0 Temporal, LocalTime 0 Temporal, LocalDateTime 0 Temporal, OffsetDateTime 0 Temporal,
        ZonedDateTime 0 Temporal, IsoDuration 0 TemporalAmount, Period 0 TemporalAmount, ZoneId 0 Object, ZoneOffset 0 ZoneId,
        DayOfWeek 0 Object, Month 0 Object, DateTimeException 0 RuntimeException,
    }
    "java.time.format." { DateTimeFormatter 0 Object, TextStyle 0 Object, DateTimeParseException 0 DateTimeException, }
    "java.time.temporal." {
        TemporalAccessor 0 Object, Temporal 0 TemporalAccessor, TemporalAmount 0 Object, TemporalField 0 Object,
        ChronoField 0 TemporalField, IsoFields 0 Object, ChronoUnit 0 Object, TemporalAdjuster 0 Object, TemporalAdjusters 0 Object,
    }
    "java.lang." {
        Throwable 0 Object, Exception 0 Throwable, RuntimeException 0 Exception, ArithmeticException 0 RuntimeException,
        ClassCastException 0 RuntimeException, IllegalArgumentException 0 RuntimeException,
        NumberFormatException 0 IllegalArgumentException, IllegalStateException 0 RuntimeException,
        IndexOutOfBoundsException 0 RuntimeException, ArrayIndexOutOfBoundsException 0 IndexOutOfBoundsException,
        StringIndexOutOfBoundsException 0 IndexOutOfBoundsException, NegativeArraySizeException 0 RuntimeException,
        NullPointerException 0 RuntimeException, UnsupportedOperationException 0 RuntimeException,
    }
    "java.util." { NoSuchElementException 0 RuntimeException, ConcurrentModificationException 0 RuntimeException, }
    "java.nio." { BufferUnderflowException 0 RuntimeException, BufferOverflowException 0 RuntimeException, }
}

impl Class {
    pub(crate) fn with_simple_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.name() == name)
    }

    /// Finds the class that a body means by a name.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|class| {
            name.strip_suffix(class.name()).is_some_and(|prefix| {
                prefix == DRIVER_PACKAGE && class.package() == CASSANDRA_PACKAGE
                    || name == class.full_name()
                    || name == class.source_name()
            })
        })
    }

    /// The shortest name under the imports that Cassandra gives a body.
    pub(crate) fn source_name(self) -> String {
        let prefix = match (self, self.package()) {
            (Self::Entry, _) => "Map.",
            (Self::Encoder | Self::Decoder, _) => "Base64.",
            (
                Self::IsoDate
                | Self::IsoDuration
                | Self::ByteBuffer
                | Self::TupleValue
                | Self::UDTValue,
                _,
            )
            | (_, "java.lang." | "java.util.") => "",
            (_, package) => package,
        };
        format!("{prefix}{}", self.name())
    }

    /// The class itself, and then its supertypes.
    pub(crate) fn ancestors(self) -> impl Iterator<Item = Self> {
        std::iter::successors(Some(self), |it| (*it != Self::Object).then(|| it.parent()))
    }

    pub(crate) fn extends(self, other: Self) -> bool {
        self.ancestors().any(|it| it == other)
    }

    pub(crate) fn primitive(self) -> Option<Primitive> {
        Primitive::ALL.into_iter().find(|it| it.wrapper() == self)
    }

    /// Whether release 0.5 lacks it.
    pub(crate) fn is_new(self) -> bool {
        self > Self::Duration
    }

    /// Whether `==` is supported, because each value exists once.
    pub(crate) fn is_enum(self) -> bool {
        matches!(self, Self::DayOfWeek | Self::Month | Self::ChronoUnit)
    }

    /// Whether it is an exception that a body must catch.
    pub(crate) fn is_checked(self) -> bool {
        self.extends(Self::Throwable) && !self.extends(Self::RuntimeException)
    }

    pub(crate) fn is_comparable(self) -> bool {
        self.primitive().is_some()
            || self.parent() == Self::Temporal
            || matches!(self, Self::IsoDuration | Self::DayOfWeek | Self::Month)
            || matches!(
                self,
                Self::String
                    | Self::BigInteger
                    | Self::BigDecimal
                    | Self::UUID
                    | Self::Date
                    | Self::ByteBuffer
            )
    }

    /// Whether `toString` is supported. For the others it shows an address, a time zone or Cassandra's internals.
    pub(crate) fn has_text(self) -> bool {
        if self.is_new() {
            let roots = [
                Self::TemporalAccessor,
                Self::TemporalAmount,
                Self::ZoneId,
                Self::DayOfWeek,
                Self::Month,
                Self::StringJoiner,
                Self::Throwable,
            ];
            return roots.into_iter().any(|it| self.extends(it));
        }
        !matches!(
            self,
            Self::Class
                | Self::Iterator
                | Self::Date
                | Self::ByteBuffer
                | Self::MathContext
                | Self::TupleValue
                | Self::UDTValue
                | Self::Duration
        )
    }

    /// Whether `hashCode` is supported for every instance, given that it is for the elements.
    pub(crate) fn has_hash_code(self) -> bool {
        self.is_comparable() && !self.is_new()
            || [Self::List, Self::Set, Self::Map, Self::Entry]
                .into_iter()
                .any(|it| self.extends(it))
    }

    pub(crate) fn of(ty: &CqlType) -> Self {
        match ty {
            CqlType::Ascii | CqlType::Text => Self::String,
            CqlType::BigInt | CqlType::Counter | CqlType::Time => Self::Long,
            CqlType::Blob | CqlType::Custom(_) => Self::ByteBuffer,
            CqlType::Boolean => Self::Boolean,
            CqlType::Date => Self::LocalDate,
            CqlType::Decimal => Self::BigDecimal,
            CqlType::Double => Self::Double,
            CqlType::Duration => Self::Duration,
            CqlType::Float => Self::Float,
            CqlType::Inet => Self::InetAddress,
            CqlType::Int => Self::Integer,
            CqlType::SmallInt => Self::Short,
            CqlType::Timestamp => Self::Date,
            CqlType::TimeUuid | CqlType::Uuid => Self::UUID,
            CqlType::TinyInt => Self::Byte,
            CqlType::Varint => Self::BigInteger,
            CqlType::List { .. } | CqlType::Vector { .. } => Self::List,
            CqlType::Set { .. } => Self::Set,
            CqlType::Map { .. } => Self::Map,
            CqlType::Tuple(_) => Self::TupleValue,
            CqlType::Udt { .. } => Self::UDTValue,
        }
    }
}

/// The type as which a body sees an argument or a result. Cassandra passes a `timeuuid` as bytes, except inside
/// another value.
pub(crate) fn outermost(ty: &CqlType) -> &CqlType {
    if matches!(ty, CqlType::TimeUuid) {
        &CqlType::Blob
    } else {
        ty
    }
}

/// The types of the elements, or of the keys and the values.
pub(crate) fn element_types(ty: &CqlType) -> impl Iterator<Item = &CqlType> {
    let parts = match ty {
        CqlType::List { element, .. }
        | CqlType::Set { element, .. }
        | CqlType::Vector { element, .. } => [Some(&**element), None],
        CqlType::Map { key, value, .. } => [Some(&**key), Some(&**value)],
        _ => [None, None],
    };
    parts.into_iter().flatten()
}

/// A static type.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Type {
    Void,
    Null,
    Primitive(Primitive),
    /// A generic class without arguments is a raw type.
    Class(Class, Vec<Type>),
    Array(Arc<Type>),
    /// A type variable in a signature of the library.
    Variable(char),
    /// An inferred type argument, which the context may still widen.
    AtLeast(Arc<Type>),
}

impl Type {
    pub(crate) const BOOLEAN: Self = Self::Primitive(Primitive::Boolean);
    pub(crate) const INT: Self = Self::Primitive(Primitive::Int);
    pub(crate) const OBJECT: Self = Self::plain(Class::Object);
    pub(crate) const STRING: Self = Self::plain(Class::String);

    pub(crate) const fn plain(class: Class) -> Self {
        Self::Class(class, Vec::new())
    }

    pub(crate) fn of(ty: &CqlType) -> Self {
        Self::Class(Class::of(ty), element_types(ty).map(Self::of).collect())
    }

    pub(crate) fn is_primitive(&self) -> bool {
        matches!(self, Self::Primitive(_))
    }

    pub(crate) fn class(&self) -> Option<Class> {
        if let Self::Class(class, _) = self {
            Some(*class)
        } else {
            None
        }
    }

    /// The primitive type that it is or wraps.
    pub(crate) fn unboxed(&self) -> Option<Primitive> {
        if let Self::Primitive(primitive) = self {
            Some(*primitive)
        } else {
            self.class()?.primitive()
        }
    }

    pub(crate) fn boxed(&self) -> Self {
        if let Self::Primitive(primitive) = self {
            Self::plain(primitive.wrapper())
        } else {
            self.clone()
        }
    }

    pub(crate) fn parts(&self) -> &[Self] {
        match self {
            Self::Class(_, arguments) => arguments,
            Self::Array(inner) | Self::AtLeast(inner) => std::slice::from_ref(inner),
            Self::Void | Self::Null | Self::Primitive(_) | Self::Variable(_) => &[],
        }
    }

    pub(crate) fn size(&self) -> usize {
        1 + self.parts().iter().map(Self::size).sum::<usize>()
    }

    pub(crate) fn is_raw(&self) -> bool {
        matches!(self, Self::Class(class, arguments) if class.arity() > arguments.len())
    }

    /// Whether it has no array, and the test holds for each class in it. A raw type holds objects.
    pub(crate) fn consists_of(&self, test: fn(Class) -> bool) -> bool {
        !matches!(self, Self::Array(_))
            && self.class().is_none_or(test)
            && (!self.is_raw() || test(Class::Object))
            && self.parts().iter().all(|part| part.consists_of(test))
    }

    /// The type that inference gives without a context.
    pub(crate) fn settled(&self) -> Self {
        match self {
            Self::AtLeast(bound) if **bound == Self::Null => Self::OBJECT,
            Self::AtLeast(bound) => bound.settled(),
            Self::Class(class, arguments) => {
                Self::Class(*class, arguments.iter().map(Self::settled).collect())
            }
            Self::Void | Self::Null | Self::Primitive(_) | Self::Array(_) | Self::Variable(_) => {
                self.clone()
            }
        }
    }

    /// Whether it converts by widening, or unchecked from a raw type. Arrays are not covariant here.
    pub(crate) fn widens_to(&self, target: &Self) -> bool {
        match (self, target) {
            (Self::Primitive(from), Self::Primitive(to)) => from.widens_to(*to),
            (Self::Null, Self::Null | Self::Class(..) | Self::Array(_))
            | (Self::Array(_), Self::Class(Class::Object, _)) => true,
            (Self::Array(from), Self::Array(to)) => from == to,
            (Self::Class(from, ours), Self::Class(to, theirs)) => {
                from.extends(*to)
                    && ours.iter().zip(theirs).all(|pair| match pair {
                        (Self::AtLeast(ours), Self::AtLeast(theirs)) => ours.is_subtype(theirs),
                        (Self::AtLeast(ours), theirs) => ours.is_subtype(theirs),
                        (ours, theirs) => ours == theirs,
                    })
            }
            _ => false,
        }
    }

    pub(crate) fn is_subtype(&self, target: &Self) -> bool {
        self.widens_to(target) && (!self.is_raw() || target.parts().is_empty())
    }

    /// Whether it converts if boxing and unboxing are allowed too.
    pub(crate) fn converts_to(&self, target: &Self) -> bool {
        if let Self::Primitive(to) = target {
            self.unboxed().is_some_and(|from| from.widens_to(*to))
        } else {
            self.boxed().widens_to(target)
        }
    }
}

/// The types, separated by commas.
pub(crate) fn listed(types: &[Type]) -> String {
    Vec::from_iter(types.iter().map(Type::to_string)).join(", ")
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Void => f.write_str("void"),
            Self::Null => f.write_str("null"),
            Self::Primitive(primitive) => f.write_str(primitive.name()),
            Self::Class(class, arguments) if arguments.is_empty() => f.write_str(class.name()),
            Self::Class(class, arguments) => write!(f, "{}<{}>", class.name(), listed(arguments)),
            Self::Array(element) => write!(f, "{element}[]"),
            Self::Variable(name) => name.fmt(f),
            Self::AtLeast(_) => self.settled().fmt(f),
        }
    }
}
